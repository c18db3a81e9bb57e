about: The sidecar reports that it is ready.
calls:
- client http://127.0.0.1:15020/healthz/ready
- client http://127.0.0.1:15021/healthz/ready
