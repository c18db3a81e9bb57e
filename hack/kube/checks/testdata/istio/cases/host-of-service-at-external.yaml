about: Any address with a Service's Host is routed.
calls:
- client http://web/ via=$external
- guest http://web/ via=$external
- guest http://web.shop/ via=$external
