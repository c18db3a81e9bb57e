// The Gateway API's conformance suite and its backend echo-basic, which TestGatewayAPIConformance in ../checks builds.
// The suite is a test of the required module. To upgrade, run go get, then
// go test -mod=mod -c -o /dev/null sigs.k8s.io/gateway-api/conformance; go mod tidy would drop that test's imports.
module isthmus.dev/isthmus/hack/kube/gatewayapi

go 1.26.6

require sigs.k8s.io/gateway-api/conformance v1.6.3 // indirect

require (
	golang.org/x/net v0.55.0 // indirect
	golang.org/x/sys v0.45.0 // indirect
	golang.org/x/text v0.37.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20260427160629-7cedc36a6bc4 // indirect
	google.golang.org/grpc v1.81.1 // indirect
	google.golang.org/protobuf v1.36.12-0.20260120151049-f2248ac996af // indirect
	sigs.k8s.io/gateway-api v1.6.3
)

tool sigs.k8s.io/gateway-api/conformance/echo-basic
