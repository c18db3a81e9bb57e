// Package tuning has the HTTP/2 windows, buffers, pings and TCP keepalives on which the translator and the agent agree.
package tuning
