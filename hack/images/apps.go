package images

import "slices"

// servers are the packages that the apps image adds to those of the tools image.
var servers = []string{
	"nginx", "nginx-common", "redis-server", "redis-tools", "postgresql-15", "postgresql-client-15", "openssl",
	"libpq5", "libuuid1", "liblzf1", "libatomic1", "libpam0g", "libaudit1", "libcap-ng0", "libc-bin", "tzdata",
	"bsdutils", // logger
}

// apps has Debian's nginx, Redis and PostgreSQL with their clients, as workloads for tests. PostgreSQL needs a user that
// /etc/passwd lists, such as 65534.
func apps(b build) (Image, error) {
	image, err := shell(b, slices.Concat(packages, servers))
	image.Env = []string{searchPath[0] + ":/usr/lib/postgresql/15/bin"}
	return image, err
}
