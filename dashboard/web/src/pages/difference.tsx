/** Difference shows a unified diff: its signs say what colours do. */
export function Difference({ text }: { text: string }) {
  const lines = text.split('\n').filter((line) => line && !/^(diff |--- |\+\+\+ )/.test(line))
  return <pre class="diff" tabIndex={0}>{lines.map((line, i) => <span key={i} class={line.startsWith('+') ? 'more' : line.startsWith('-') ? 'less' : ''}>{line + '\n'}</span>)}</pre>
}
