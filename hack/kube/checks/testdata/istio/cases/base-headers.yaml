about: Repeated, empty and unusual headers pass.
calls:
- 'client http://web/ x-a:1 x-a:2 x_under:3 cookie:a=1 x-empty:'
- client http://web/ x-forwarded-for:192.0.2.1 x-forwarded-proto:https x-forwarded-host:a
