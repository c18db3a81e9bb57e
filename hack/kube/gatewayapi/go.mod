// The Gateway API's conformance suite and its backend echo-basic, which TestGatewayAPIConformance in ../checks builds.
// The suite is a test of the required module. To upgrade, run go get, then
// go test -mod=mod -c -o /dev/null sigs.k8s.io/gateway-api/conformance; go mod tidy would drop that test's imports.
module isthmus.dev/isthmus/hack/kube/gatewayapi

go 1.27.5

require (
	sigs.k8s.io/gateway-api v1.7.1
	sigs.k8s.io/gateway-api-conformance-images v0.2.0
	sigs.k8s.io/gateway-api/conformance v1.7.0
)

require (
	golang.org/x/net v0.61.0 // indirect
	golang.org/x/sys v0.49.0 // indirect
	golang.org/x/text v0.43.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20260706201446-f0a921348800 // indirect
	google.golang.org/grpc v1.84.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)

tool sigs.k8s.io/gateway-api-conformance-images/echo-basic
