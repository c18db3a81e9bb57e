about: An escaped zero byte.
calls:
- client http://web/a%00b
