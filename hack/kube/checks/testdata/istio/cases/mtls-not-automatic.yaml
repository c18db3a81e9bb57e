about: Automatic mTLS is off.
meshConfig: {enableAutoMtls: false}
calls:
- client http://web/ differs=mtls-stays-on
