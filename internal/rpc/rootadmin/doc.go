// Package rootadmin is the generated code of the admin API's RootCertification service.
package rootadmin
