about: A pod calls itself.
calls:
- web http://web/
- web http://$web:8080/
- web tcp://web:7000
