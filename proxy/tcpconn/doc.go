// Package tcpconn lists, probes and destroys the TCP sockets of a network namespace. Its subpackages each watch one kind of
// connection.
package tcpconn
