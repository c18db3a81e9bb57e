package checks

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// firstExports are a working export, a headless one and one without a Service, in the older API version.
const firstExports = `
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: web, namespace: NS}
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: headless, namespace: NS}
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: absent, namespace: NS}
`

// exportStatus checks that working exports look healthy and broken ones do not, and that an export may precede its Service.
func (l *mcsLab) exportStatus(t *testing.T) {
	const web = "selector: {pod: db-0}, ports: [{name: http, port: 80, targetPort: 8080}]"
	l.west.service(t, "web", web)
	l.west.service(t, "headless", "clusterIP: None, selector: {pod: db-0}, ports: [{port: 8080}]")
	l.west.apply(t, l.west.ns, firstExports)
	t.Cleanup(func() { l.west.run(t, "delete", "serviceexport", "web", "headless", "absent") })
	l.west.exportService(t, "udp-only", "selector: {pod: db-0}, ports: [{port: 53, protocol: UDP}]")

	for name, kind := range map[string]string{"web": "ClusterSetIP", "headless": "Headless"} {
		l.west.await(t, serviceExports, name, hasCondition("Valid=True/Valid"), exportReady, hasCondition("Conflict=False/NoConflicts"))
		for _, n := range []mcsNamespace{l.east, l.west} {
			n.imports(t, name, hasType(kind), hasClusters("west"))
		}
	}
	older := serviceImports
	older.Version = "v1alpha1"
	ip := l.east.await(t, older, "web", hasType("ClusterSetIP"), hasPorts("http:80/TCP")).Spec.IPs[0]
	for _, c := range l.clients() {
		c.resolves(t, l.east.host("web"), ip)
	}
	l.plain.resolvesSRV(t, "_http._tcp."+l.east.host("web"), "80 "+l.east.host("web"))

	for name, reason := range map[string]string{"absent": "NoService", "udp-only": "InvalidServiceType"} {
		l.west.await(t, serviceExports, name, hasCondition("Valid=False/"+reason), notReady)
		l.east.lacksImport(t, name)
	}
	l.west.service(t, "absent", web)
	l.west.await(t, serviceExports, "absent", hasCondition("Valid=True/Valid"), exportReady)
	l.east.imports(t, "absent")
	l.plain.reaches(t, httpTo(l.east.host("absent"), 80), 1, l.west, "db-0")
}

// notGranted exports from a namespace that the authority has not granted to the cluster.
func (l *mcsLab) notGranted(t *testing.T) {
	const ns = "mcs-not-granted"
	east, west := mcsNamespace{l.east.cluster, ns}, mcsNamespace{l.west.cluster, ns}
	east.create(t)
	west.create(t)
	west.exportService(t, "web", echoPorts)
	west.await(t, serviceExports, "web", hasCondition("Ready=False/Failed", ns))
	east.lacksImport(t, "web")
	east.isthmus(t, "", "cluster", "grant", "west", ns)
	west.await(t, serviceExports, "web", exportReady)
	east.await(t, serviceImports, "web", hasClusters("west"))
}

// properties checks what an import carries from its Service and its export, and that it follows their changes.
func (l *mcsLab) properties(t *testing.T) {
	const name = "properties"
	const ports = "selector: {pod: db-0}, ports: [{name: web, port: 80, targetPort: 8080, appProtocol: http}, {name: udp, port: 80, protocol: UDP}]"
	l.west.service(t, name, ports+", sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 77}}, "+
		"internalTrafficPolicy: Local, trafficDistribution: PreferClose")
	l.west.export(t, name, "private: export", "exportedLabels: {team: blue, tier: gold}, exportedAnnotations: {example.com/owner: ann}")
	l.west.run(t, "label", "service/"+name, "serviceexport/"+name, "private=yes")
	l.west.run(t, "annotate", "service/"+name, "private=service")
	carries := func(spec, metadata string) mcsCheck {
		return func(o *mcsObject) error {
			s := o.Spec
			return errors.Join(
				equal("the spec", []any{s.SessionAffinity, s.SessionAffinityConfig.ClientIP.TimeoutSeconds, s.InternalTrafficPolicy, s.TrafficDistribution}, spec),
				equal("the metadata", strings.Join([]string{o.Labels["team"], o.Labels["tier"], o.Annotations["example.com/owner"]}, ","), metadata),
				equal("what is not exported", o.Labels["private"]+o.Annotations["private"], ""), equal(importLabel, o.Labels[importLabel], name),
				wants(asJSON(s.Ports), nil, `"appProtocol":"http"`), equal("endpointSliceObjects", o.Status.EndpointSliceObjects, "Present"))
		}
	}
	for _, n := range []mcsNamespace{l.east, l.west} {
		n.imports(t, name, hasPorts("udp:80/UDP", "web:80/TCP"), carries("[ClientIP 77 Local PreferClose]", "blue,gold,ann"))
	}
	l.west.service(t, name, ports+", sessionAffinity: None, internalTrafficPolicy: Cluster")
	l.west.export(t, name, "private: export", "exportedLabels: {team: red}")
	for _, n := range []mcsNamespace{l.east, l.west} {
		n.imports(t, name, carries("[None 0 Cluster ]", "red,,"))
	}
}

// exportsFirst waits until every new export is younger than an existing one. Creation times have whole seconds.
func (n mcsNamespace) exportsFirst(t *testing.T, name string) {
	t.Helper()
	created := n.await(t, serviceExports, name, exportReady).CreationTimestamp
	eventually(t, "the next second", func() error {
		if time.Now().Unix() <= created.Unix() {
			return fmt.Errorf("the export was created at %v", created)
		}
		return nil
	})
}

// conflicts lets west export first. East precedes it in the federation document, so only the age makes west win.
func (l *mcsLab) conflicts(t *testing.T) {
	const selector = "selector: {pod: db-0}, "
	const usual, affinity = selector + echoPorts, ", sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: %d}}"
	type side struct{ service, export, value string }
	tests := []struct {
		reason     string
		west, east side
		// seen returns the part of the import in which west's value must be.
		seen func(*mcsObject) any
	}{
		{"PortConflict", side{selector + "ports: [{name: http, port: 8123}]", "", "8123"}, side{selector + "ports: [{name: http, port: 8456}]", "", "8456"},
			func(o *mcsObject) any { return portList(o.Spec.Ports) }},
		{"TypeConflict", side{usual, "", "ClusterSetIP"}, side{usual + ", clusterIP: None", "", "Headless"}, func(o *mcsObject) any { return o.Spec.Type }},
		{"SessionAffinityConflict", side{usual + ", sessionAffinity: ClientIP", "", "ClientIP"}, side{usual, "", "None"},
			func(o *mcsObject) any { return o.Spec.SessionAffinity }},
		{"SessionAffinityConfigConflict", side{usual + fmt.Sprintf(affinity, 123), "", "123"}, side{usual + fmt.Sprintf(affinity, 456), "", "456"},
			func(o *mcsObject) any { return o.Spec.SessionAffinityConfig }},
		{"InternalTrafficPolicyConflict", side{usual + ", internalTrafficPolicy: Local", "", "Local"}, side{usual, "", "Cluster"},
			func(o *mcsObject) any { return o.Spec.InternalTrafficPolicy }},
		{"TrafficDistributionConflict", side{usual + ", trafficDistribution: PreferClose", "", "PreferClose"}, side{usual, "", "unset"},
			func(o *mcsObject) any { return o.Spec.TrafficDistribution }},
		{"LabelsConflict", side{usual, "exportedLabels: {old: blue}", "blue"}, side{usual, "exportedLabels: {young: green}", "green"},
			func(o *mcsObject) any { return o.Labels }},
		{"AnnotationsConflict", side{usual, "exportedAnnotations: {old: blue}", "blue"}, side{usual, "exportedAnnotations: {young: green}", "green"},
			func(o *mcsObject) any { return o.Annotations }},
	}
	for _, test := range tests {
		l.west.service(t, strings.ToLower(test.reason), test.west.service)
		l.west.export(t, strings.ToLower(test.reason), "", test.west.export)
	}
	for _, test := range tests {
		l.west.exportsFirst(t, strings.ToLower(test.reason))
		l.east.service(t, strings.ToLower(test.reason), test.east.service)
		l.east.export(t, strings.ToLower(test.reason), "", test.east.export)
	}
	for _, test := range tests {
		name := strings.ToLower(test.reason)
		for _, n := range []mcsNamespace{l.east, l.west} {
			n.await(t, serviceExports, name, hasCondition("Conflict=True/"+test.reason, "east", "west", test.west.value, test.east.value))
			n.await(t, serviceImports, name, hasClusters("east", "west"), func(o *mcsObject) error {
				seen := fmt.Sprint(test.seen(o))
				if !strings.Contains(seen, test.west.value) || strings.Contains(seen, test.east.value) {
					return fmt.Errorf("got %s, want %s and not %s", seen, test.west.value, test.east.value)
				}
				return nil
			})
		}
	}
	l.west.remove(t, serviceExports, "portconflict")
	l.east.await(t, serviceExports, "portconflict", hasCondition("Conflict=False/NoConflicts"))
	l.west.imports(t, "portconflict", hasPorts("http:8456/TCP"), hasClusters("east"))
}

// changingType turns an exported Service headless and ExternalName, and back each time.
func (l *mcsLab) changingType(t *testing.T) {
	const name, spec = "changing", "selector: {pod: db-0}, " + echoPorts
	works := func() {
		t.Helper()
		l.west.await(t, serviceExports, name, hasCondition("Valid=True/Valid"), exportReady)
		l.east.imports(t, name, hasType("ClusterSetIP"))
		for _, c := range l.clients() {
			c.reaches(t, httpTo(l.east.host(name), 80), 1, l.west, "db-0")
		}
	}
	recreate := func(spec string) { // the cluster IP is immutable
		l.west.run(t, "delete", "service", name)
		l.west.service(t, name, spec)
	}
	l.west.exportService(t, name, spec)
	works()

	recreate(spec + ", clusterIP: None")
	l.east.imports(t, name, hasType("Headless"))
	eventually(t, "the derived Service is deleted", func() error { return l.east.lacks(t, coreServices, derivedName(name)) })
	l.plain.resolves(t, l.east.host(name), l.west.started(t, "db-0").Status.PodIP)
	l.meshed.reaches(t, httpTo(l.east.host(name), 8080), 1, l.west, "db-0")
	recreate(spec + ", type: ClusterIP")
	works()

	l.west.service(t, name, spec+", type: ExternalName, externalName: elsewhere.example")
	l.west.await(t, serviceExports, name, hasCondition("Valid=False/InvalidServiceType", "ExternalName"), notReady)
	l.east.lacksImport(t, name)
	l.west.lacksImport(t, name)
	l.west.service(t, name, spec+", type: ClusterIP")
	works()
}
