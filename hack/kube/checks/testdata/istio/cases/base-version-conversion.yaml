about: The port decides which HTTP version the application gets.
calls:
- client h2c://web/
- client http://web:8082/
