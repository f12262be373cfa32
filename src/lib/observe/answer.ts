/** Formats a raw HTTP response. Pure. */

export type AnswerStatus = '200 OK' | '404 Not Found' | '405 Method Not Allowed' | '500 Internal Server Error' | '503 Service Unavailable'

export const HEAD_END = '\r\n\r\n'

const PROMETHEUS_TEXT = 'text/plain; version=0.0.4; charset=utf-8'

export function answer(status: AnswerStatus, body: string, contentType = PROMETHEUS_TEXT): string {
  const headers = [
    `HTTP/1.1 ${status}`,
    `content-type: ${contentType}`,
    `content-length: ${Buffer.byteLength(body)}`,
    'cache-control: no-store',
    'connection: close',
  ]
  return `${headers.join('\r\n')}${HEAD_END}${body}`
}
