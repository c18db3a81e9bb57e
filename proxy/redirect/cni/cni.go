// Package cni installs a pod's traffic redirect from the node, so that the pod needs no privileged init container.
// It has three parts:
//
//   - The plugin (plugin.go) runs on the node for every new pod. It passes the pod's network namespace to the node agent.
//     It holds no credential, and it succeeds if the agent does not respond, so it cannot keep a pod from starting.
//   - The node agent (agent.go) reads the pod from the API server and installs the rules (rules.go). It also keeps the
//     plugin in the node's CNI configuration.
//   - The init container (await.go) holds the pod back until it observes the redirect. While it waits, it listens on a
//     socket in the pod's network namespace, where the agent finds it and installs the missing rules (repair.go).
//
// Only the init container is needed for safety.
//
// A plugin that needs a token blocks every pod once that expires, including the pod that would renew it
// (https://github.com/istio/istio/issues/60668).
//
// A pod that missed the plugin is repaired in place. Recreating it would lose pods without a controller, and need permission to
// delete any pod. Searching /proc for it would need hostPID and SYS_PTRACE.
//
// Under CRI-O and Multus, every pod is repaired. They delete a pod's network with the configuration that created it. That would fail
// if the configuration named a plugin that has been uninstalled.
//
// A terminating node agent leaves the plugin for its successor, unless it sees that its DaemonSet is gone or uses other directories.
package cni

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
)

// The plugin and the init container each send one request to the agent and read one response, as JSON in a
// SOCK_SEQPACKET message. They may belong to another release than the agent, so fields can only be added.
const (
	network = "unixpacket"
	// waitingSocket is an abstract socket, so each network namespace has its own.
	waitingSocket = "@isthmus-cni"
	maxMessage    = 8 << 10

	// apiTimeout is the delay of every new pod while the API server does not respond.
	apiTimeout = 2 * time.Second
	// exchangeTimeout limits a request and its response.
	exchangeTimeout = 5 * time.Second
)

// request asks for the redirect in one pod.
type request struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	UID       string `json:"uid"`
	// Nameservers are those in the pod's resolv.conf.
	Nameservers []string `json:"nameservers"`
	// Check asks whether the rules are present, and changes nothing.
	Check bool `json:"check,omitempty"`
}

func (r request) pod() string { return r.Namespace + "/" + r.Name }

type response struct {
	Error string `json:"error,omitempty"`
	Hint  string `json:"hint,omitempty"`
}

func responseOf(err error) response {
	if err == nil {
		return response{}
	}
	text := err.Error()
	// An error may quote a pod's arguments, and JSON can need six bytes for one.
	return response{Error: text[:min(len(text), maxMessage/8)], Hint: hint.Of(err)}
}

func (r response) err() error {
	if r.Error == "" {
		return nil
	}
	return hint.Wrap(errors.New(r.Error), r.Hint)
}

// exchange sends a request with the file descriptors fds, and returns the response.
func exchange(conn *net.UnixConn, r request, fds ...int) (response, error) {
	var answer response
	if err := conn.SetDeadline(time.Now().Add(exchangeTimeout)); err != nil {
		return answer, err
	}
	if err := send(conn, r, fds...); err != nil {
		return answer, err
	}
	return answer, receive(conn, &answer)
}

func send(conn *net.UnixConn, message any, fds ...int) error {
	text, err := json.Marshal(message)
	if err != nil {
		return err
	}
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	_, _, err = conn.WriteMsgUnix(text, rights, nil)
	return err
}

// receive reads one message. The kernel discards any file descriptors that come with it.
func receive(conn *net.UnixConn, message any) error {
	text := make([]byte, maxMessage)
	n, err := conn.Read(text)
	if err != nil {
		return err
	}
	return json.Unmarshal(text[:n], message)
}

// receiveWithFD reads one message and the file descriptor that comes with it, which the caller must close.
func receiveWithFD(conn *net.UnixConn, message any) (int, error) {
	text, control := make([]byte, maxMessage), make([]byte, unix.CmsgSpace(4))
	n, controlLen, _, _, err := conn.ReadMsgUnix(text, control)
	if err != nil {
		return -1, err
	}
	var fds []int
	if messages, err := unix.ParseSocketControlMessage(control[:controlLen]); err == nil && len(messages) > 0 {
		fds, _ = unix.ParseUnixRights(&messages[0])
	}
	if err = json.Unmarshal(text[:n], message); err == nil && len(fds) != 1 {
		err = fmt.Errorf("the message has %d file descriptors, want 1", len(fds))
	}
	if err != nil {
		for _, fd := range fds {
			unix.Close(fd)
		}
		return -1, err
	}
	return fds[0], nil
}
