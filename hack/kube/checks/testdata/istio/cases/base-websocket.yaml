about: A WebSocket upgrade passes.
calls:
- client http://web/chat connection:upgrade upgrade:websocket
- client http://web:8081/chat connection:upgrade upgrade:websocket
