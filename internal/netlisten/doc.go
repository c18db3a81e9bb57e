// Package netlisten makes listeners: private Unix sockets, and queues of connections that were accepted elsewhere.
package netlisten
