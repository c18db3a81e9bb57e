about: A pod's address is reached in plaintext, also on a port of no Service.
calls:
- client http://$web:8080/
- client http://$web:8090/
- client tcp://$web:7000
