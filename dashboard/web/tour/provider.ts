// A real OIDC provider on loopback. Its built-in pages load a font from the Internet, so it has pages of its own.
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
// @ts-expect-error: the package has no type declarations
import Provider from 'oidc-provider'

const form = '<!doctype html><title>Provider</title><form><input name="user" aria-label="User"><button>Continue</button></form>'

/** provide starts a provider for the client "isthmus". Groups lists the groups of each user. */
export async function provide(callback: string, secret: string, groups: Record<string, string[]>) {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const provider = new Provider(issuer, {
    clients: [{ client_id: 'isthmus', client_secret: secret, redirect_uris: [callback] }],
    jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
    cookies: { keys: [randomUUID()] },
    features: { devInteractions: { enabled: false }, rpInitiatedLogout: { enabled: false } },
    pkce: { required: () => true },
    claims: { email: ['email', 'email_verified'], profile: ['groups'] },
    conformIdTokenClaims: false, // puts those claims into the ID token
    ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    fetch: () => { throw new Error('the provider must make no request') },
    renderError: (context: { body: unknown }, error: unknown) => { context.body = error },
    findAccount: (_: unknown, id: string) => ({ accountId: id, claims: () => ({ sub: id, email: `${id}@example.com`, email_verified: true, groups: groups[id] }) }),
  })
  const interact = async (request: IncomingMessage, response: ServerResponse, accountId: string | null) => {
    if (!accountId) return response.setHeader('Content-Type', 'text/html').end(form)
    const grant = new provider.Grant({ accountId, clientId: 'isthmus' })
    grant.addOIDCScope('openid email profile')
    return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } })
  }
  const standard = provider.callback()
  server.on('request', (request, response) => {
    const url = new URL(request.url!, issuer)
    void (url.pathname.startsWith('/interaction/') ? interact(request, response, url.searchParams.get('user')) : standard(request, response))
  })
  return { issuer, close: () => { server.close().closeAllConnections() } }
}
