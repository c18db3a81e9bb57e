about: The application learns the client's identity.
calls:
- client http://web/ see=>x-forwarded-client-cert differs=identity-header
