// Package transferadmin is the generated admin API that moves the role of the authority.
package transferadmin
