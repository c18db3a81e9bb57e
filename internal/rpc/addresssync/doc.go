// Package addresssync is the generated API by which members announce their gateway addresses to each other.
package addresssync
