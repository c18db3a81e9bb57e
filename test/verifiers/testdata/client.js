// Reads lines "PORT ROOT HOST", where the host "-" means any, and prints "ok" or the error of each handshake.
const fs = require('node:fs')
const tls = require('node:tls')

function handshake(port, root, host) {
  const name = host === '-' ? { checkServerIdentity: () => undefined } : { servername: host }
  return new Promise((resolve) => {
    const socket = tls.connect({ host: '127.0.0.1', port: Number(port), ca: fs.readFileSync(root), ...name }, () => {
      socket.destroy()
      resolve('ok')
    })
    socket.on('error', (e) => resolve(e.message.replaceAll('\n', ' ')))
  })
}

async function main() {
  for (const line of fs.readFileSync(0, 'utf8').trim().split('\n')) {
    console.log(await handshake(...line.split(' ')))
  }
}

main()
