about: A pod without a sidecar gets plaintext.
calls:
- client http://plain.outside/
- client tcp://plain.outside:7000
