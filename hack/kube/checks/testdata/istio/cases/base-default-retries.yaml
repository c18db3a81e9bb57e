about: What is retried without a route.
calls:
- client grpc://web:9090/a/b?code=14&until=2 differs=retries
- client http://web/?reset&until=2 differs=retries
- client POST http://web/?reset&until=2
