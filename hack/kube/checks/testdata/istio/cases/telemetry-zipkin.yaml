about: With Zipkin, proxies start B3 traces.
meshConfig:
  defaultProviders: {tracing: [zipkin]}
  extensionProviders: [{name: zipkin, zipkin: {service: plain.outside.svc.cluster.local, port: 80}}]
calls:
- client http://web/ see=>x-b3-traceid,>x-b3-spanid
