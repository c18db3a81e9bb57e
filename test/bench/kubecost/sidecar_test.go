package kubecost

import (
	"bytes"
	"fmt"
	"net"
	"time"
)

// headless measures what a new pod of a headless Service costs a sidecar that calls nothing. No Sidecar limits Istio's.
func (t trial) headless() {
	c, added := t.east, min(5, *headless)
	c.store(t.B, namespace("data"))
	for i := range *headless {
		c.store(t.B, c.objects(database("data", i, 3))...)
	}
	t.mesh.controlPlane(t.B, c)
	client := pod{namespace: "front", app: "client", name: "client", ip: c.ip(10)}
	m := newMeter(t.B, t.mesh.sidecar(t.B, c, client).family(), 2*time.Second, 3)
	var costs []float64
	for i := range added {
		s := database("data", i, 4)
		costs = append(costs, m.cost(t.B, func() { c.store(t.B, c.pod(s.pods[3]), s.slice()) }))
	}
	memory := m.mib(t.B, "RssAnon")
	for i := range added {
		t.expectTLS(client, database("data", i, 4).pods[3].ip+":5432")
	}
	t.record(median(costs), "headless: %d Services: sidecar's CPU ms per pod", *headless)
	t.record(memory, "headless: %d Services: sidecar's private MiB", *headless)
}

// expectTLS proves that a client's sidecar knows an address: it would pass plaintext to an unknown one.
func (t trial) expectTLS(client pod, address string) {
	listener, err := net.Listen("tcp", address)
	check(t.B, err)
	defer listener.Close()
	out, err := client.dial("tcp", address)
	check(t.B, err)
	defer out.Close()
	_, err = out.Write([]byte("plaintext\n"))
	check(t.B, err)
	deadline := time.Now().Add(time.Minute)
	check(t.B, listener.(*net.TCPListener).SetDeadline(deadline))
	in, err := listener.Accept()
	check(t.B, err)
	defer in.Close()
	check(t.B, in.SetDeadline(deadline))
	const handshake = 22
	first := make([]byte, 1)
	if _, err := in.Read(first); err != nil || first[0] != handshake {
		t.Fatalf("the new pod at %s received %q, %v; want a TLS handshake", address, first, err)
	}
}

// memory measures two sidecars, whose applications have connected to 11 hosts and to all. They send no request.
func (t trial) memory() {
	c, counts := t.east, []int{11, t.east.services}
	t.mesh.controlPlane(t.B, c)
	var hosts []string
	for i := range c.services {
		hosts = append(hosts, serviceAt(i).host())
	}
	var sidecars []*proxy
	for k, n := range counts {
		client := pod{namespace: fmt.Sprint("front", n), app: "client", name: fmt.Sprint("client", n), ip: c.ip(10 + k)}
		t.mesh.scope(t.B, c, client.namespace, hosts[:n])
		sidecars = append(sidecars, t.mesh.sidecar(t.B, c, client))
		for i := range n {
			conn, err := client.dial("tcp", serviceAt(i).vip+":8080")
			check(t.B, err)
			time.AfterFunc(2*time.Second, func() { _ = conn.Close() })
			time.Sleep(30 * time.Millisecond)
		}
	}
	sidecars[1].family().settle(t.B, 30*time.Second) // for the agents to return freed memory
	for k, n := range counts {
		of := sidecars[k].family()
		both, agent := of.mib(t.B, "RssAnon"), of[:1].mib(t.B, "RssAnon")
		clusters, err := get(sidecars[k].admin, "http://127.0.0.1:15000/clusters")
		check(t.B, err)
		for i, host := range hosts {
			if has := bytes.Contains(clusters, []byte("|"+host+"::")); has != (i < n) {
				t.Fatalf("the sidecar with %d hosts has %s: %t", n, host, has)
			}
		}
		t.record(both, "memory: %d hosts: sidecar's private MiB", n)
		t.record(agent, "memory: %d hosts: of that, the agent", n)
	}
}
