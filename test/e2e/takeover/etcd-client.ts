/** The one call of etcd's API that the tests of kine need. */
import type { ClientHttp2Session } from 'node:http2'

/** A field of a protobuf message that is bytes, shorter than 128. */
const bytes = (field: number, value: Uint8Array): Buffer => Buffer.concat([Buffer.from([field * 8 + 2, value.length]), value])

/** As the API server creates an object: put it if the key is at revision 0. @returns whether etcd's API says that it succeeded */
export async function createKey(session: ClientHttp2Session, key: string, timeoutMs = 20_000): Promise<boolean> {
  const name = Buffer.from(key)
  const isAtRevision0 = Buffer.concat([Buffer.from([2 * 8, 2]), bytes(3, name)])
  const put = Buffer.concat([bytes(1, name), bytes(2, Buffer.from('value'))])
  const message = Buffer.concat([bytes(1, isAtRevision0), bytes(2, bytes(2, put))])
  const head = Buffer.alloc(5)
  head.writeUInt32BE(message.length, 1)
  const call = session.request({
    ':method': 'POST',
    ':path': '/etcdserverpb.KV/Txn',
    'content-type': 'application/grpc',
    te: 'trailers',
    'grpc-timeout': `${timeoutMs}m`,
  })
  call.end(Buffer.concat([head, message]))
  const chunks: Buffer[] = []
  for await (const chunk of call) chunks.push(chunk as Buffer)
  // Behind the header of the answer, which is its first field.
  const answer = Buffer.concat(chunks).subarray(5)
  return (
    answer.length > 0 &&
    answer
      .subarray(2 + (answer[1] ?? 0))
      .subarray(0, 2)
      .equals(Buffer.from([2 * 8, 1]))
  )
}
