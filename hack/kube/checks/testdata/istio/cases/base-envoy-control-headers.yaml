about: An application sets a timeout or retries by header.
calls:
- client http://web/?delay=300ms x-envoy-upstream-rq-timeout-ms:50
- client http://web/?status=500&until=2 x-envoy-retry-on:5xx
