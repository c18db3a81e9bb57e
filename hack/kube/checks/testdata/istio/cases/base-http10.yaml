about: HTTP/1.0.
calls:
- client http10://web/ differs=http10
