about: A request gets an ID, or keeps the client's.
calls:
- client http://web/ see=>x-request-id
- client http://web/ x-request-id:mine see=>x-request-id
