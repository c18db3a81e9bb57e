about: Error responses are not retried.
calls:
- client http://web/?status=503
- client http://web/?status=500
- client http://web/?status=404
