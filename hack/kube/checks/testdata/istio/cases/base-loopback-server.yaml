about: A server on loopback is reached only from its pod.
calls:
- client http://$web:8070/
- web http://127.0.0.1:8070/
