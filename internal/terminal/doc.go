// Package terminal prints for people and programs: tables, JSON, YAML and a live screen.
package terminal
