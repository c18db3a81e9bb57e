// Package adminjson has the JSON documents that the CLI and the dashboard share.
package adminjson
