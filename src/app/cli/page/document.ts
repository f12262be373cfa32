/** The status page: one self-contained document whose parts are replaced. Pure, apart from hashing its security policy. */
import { createHash } from 'node:crypto'

const STYLE = `
:root { color-scheme: light dark; --line: #767676 }
body { font: 1.05rem/1.45 system-ui, sans-serif; margin: 0 auto; max-width: 62rem; padding: .75rem }
h1 { font-size: clamp(2.8rem, 14.5vw, 7rem); line-height: 1; margin: 0 }
h2 { font-size: 1.15rem; margin: 1.2rem 0 .3rem }
p { margin: .3rem 0 }
.answer { border: .15rem solid; border-radius: .6rem; padding: .7rem 1rem 1rem }
.wait { border: .4rem dashed }
.no { border: .4rem solid; background: CanvasText; color: Canvas }
.next { font-weight: 700 }
li span { display: inline-block; max-width: 100%; overflow-wrap: anywhere }
#rooms { display: grid; gap: .6rem; grid-template-columns: repeat(auto-fit, minmax(15rem, 1fr)) }
.room { border: 1px solid var(--line); border-radius: .4rem; padding: .1rem .8rem .5rem }
.room h2 { margin-top: .5rem }
.wide { overflow-x: auto }
table { border-collapse: collapse; font-size: .92rem; font-variant-numeric: tabular-nums }
#evidence td, #way td, #history td:nth-child(-n+2) { white-space: nowrap }
#way tr:not(:last-child) td { border: 0 }
.why { margin: 0; max-width: min(90vw, 60rem); white-space: normal; font-size: .85rem }
th, td { border-bottom: 1px solid var(--line); padding: .2rem .8rem .2rem 0; text-align: left; vertical-align: top }
#stale { background: CanvasText; color: Canvas; font-weight: 700; padding: .6rem; position: sticky; top: 0 }
footer { margin: 1.5rem 0; font-size: .85rem }
`

/** Each update replaces whole parts, which the server has already escaped. */
const SCRIPT = `
const stale = document.getElementById('stale')
let heardAt = Date.now()
const source = new EventSource('live')
source.onmessage = ({ data }) => {
  heardAt = Date.now()
  for (const [id, part] of Object.entries(JSON.parse(data))) document.getElementById(id).innerHTML = part
}
setInterval(() => {
  const seconds = Math.round((Date.now() - heardAt) / 1000)
  stale.hidden = seconds < 5
  stale.textContent = 'NOT LIVE: nothing was heard for ' + seconds + ' s. The data below is outdated.'
}, 1000)
`

const digest = (text: string): string => `'sha256-${createHash('sha256').update(text).digest('base64')}'`

export const POLICY = `default-src 'none'; style-src ${digest(STYLE)}; script-src ${digest(SCRIPT)}; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`

export const DOCUMENT = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="icon" href="data:,">
<title id="title">roomfence</title>
<style>${STYLE}</style>
<p id="stale" role="alert" hidden></p>
<main>
<div id="answer" aria-live="polite"></div>
<h2>Rooms</h2><div id="rooms"></div>
<h2>VMs</h2><div id="way"></div>
<h2>Who is heard, and when last</h2><div id="evidence"></div>
<h2>History</h2><div id="history"></div>
</main>
<footer id="foot"></footer>
<script>${SCRIPT}</script>
</html>
`
