// Package addressadmin is the generated admin API for gateway addresses that the federation document does not list.
package addressadmin
