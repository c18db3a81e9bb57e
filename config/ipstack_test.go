package config

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

func TestAddressesAreJudgedByTheIPStack(t *testing.T) {
	istio := func(kind, spec string) string {
		return "{apiVersion: networking.istio.io/v1, kind: " + kind + ", metadata: {name: a}, spec: {" + spec + "}}"
	}
	entry := func(fields string) string {
		return istio("ServiceEntry", "hosts: [a.test], ports: [{number: 80, name: tcp, protocol: TCP}], "+fields)
	}
	endpoint := func(a string) string { return entry("resolution: STATIC, endpoints: [{address: '" + a + "'}]") }
	const ok, warns, fails = "", mesh.LevelWarning, mesh.LevelError
	for text, want := range map[string][3]mesh.Level{ // IPv4, dual, IPv6
		entry("addresses: ['2001:db8::/64']"):               {warns, ok, ok},
		entry("addresses: ['::ffff:192.0.2.1']"):            {warns, fails, fails},
		endpoint("2001:db8::1"):                             {fails, ok, ok},
		endpoint("192.0.2.1"):                               {ok, ok, ok},
		endpoint("::1"):                                     {fails, fails, fails},
		endpoint("::6"):                                     {fails, fails, fails},
		endpoint("::ffff:127.0.0.2"):                        {fails, fails, fails},
		endpoint("fd00:ec2::254"):                           {fails, fails, fails},
		endpoint("64:ff9b::169.254.0.1"):                    {fails, fails, fails},
		endpoint("64:ff9b::192.0.2.1"):                      {fails, ok, ok},
		endpoint("2001:2::f0f0:1"):                          {fails, fails, fails},
		istio("WorkloadEntry", "address: '2001:db8::1'"):    {fails, ok, ok},
		istio("WorkloadEntry", "address: '::6'"):            {fails, fails, fails},
		istio("WorkloadEntry", "address: 'fe80::1%eth0'"):   {fails, fails, fails},
		istio("WorkloadEntry", "address: 'fd00:ec2::254'"):  {fails, fails, fails},
		istio("WorkloadEntry", "address: '2001:2::f0f0:1'"): {fails, fails, fails},
	} {
		var got [3]mesh.Level
		for i, stack := range []ipstack.Stack{ipstack.IPv4, ipstack.Dual, ipstack.IPv6} {
			_, findings := DecodeForKubernetes([]File{{Data: []byte(text), IPStack: stack}}, "shop")
			for _, level := range []mesh.Level{warns, fails} {
				if slices.ContainsFunc(findings, func(f mesh.Finding) bool { return f.Level == level }) {
					got[i] = level
				}
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestGatewayAddressIsOfThePrimaryFamily(t *testing.T) {
	for address, primary := range map[string][]ipstack.Stack{"192.0.2.1": {ipstack.IPv4, ipstack.Dual}, "2001:db8::1": {ipstack.IPv6}} {
		text := "{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: a}, spec: {gatewayClassName: isthmus, " +
			"addresses: [{value: '" + address + "'}], listeners: [{name: http, port: 80, protocol: HTTP}]}}"
		for _, stack := range []ipstack.Stack{ipstack.IPv4, ipstack.Dual, ipstack.IPv6} {
			objects, _ := DecodeForKubernetes([]File{{Data: []byte(text), IPStack: stack}}, "shop")
			compiled, _ := json.Marshal(objects[0].Value)
			if rejected := strings.Contains(string(compiled), "UnsupportedAddress"); rejected == slices.Contains(primary, stack) {
				t.Errorf("%s with stack %q: rejected is %v", address, stack, rejected)
			}
		}
	}
}
