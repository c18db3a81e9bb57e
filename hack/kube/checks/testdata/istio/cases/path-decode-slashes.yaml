about: DECODE_AND_MERGE_SLASHES.
meshConfig: {pathNormalization: {normalization: DECODE_AND_MERGE_SLASHES}}
calls:
- client http://web/a%2f%2Fb
- client http://web/a%5cb
- client http://web/a%2f..%2fb
- client http://web/a%252fb
