about: The headers that proxies add about themselves.
calls:
- client http://web/ see=>x-envoy-attempt-count,<server differs=proxy-headers
- client http://plain.outside/ see=>x-isthmus-peer differs=proxy-headers
