about: Requests and connections reach both pods.
calls:
- client http://reviews/
- client tcp://reviews:7000
