//go:build long

package e2e

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"
)

// databaseServers runs MySQL on ports 3306, 7306 and 7307, and MongoDB on ports 7017 and 7018. Each process has one port.
const databaseServers = `set -e
PATH=$1:$PATH
cd "$2"
mysql="mysqld --no-defaults --user=$(id -un) --mysqlx=OFF --skip-log-bin --performance-schema=OFF --innodb-redo-log-capacity=8M"
$mysql --initialize-insecure --datadir="$PWD/empty"
echo "CREATE USER app IDENTIFIED BY 'secret';" >init.sql
for port in 3306 7306 7307; do
  cp -a empty $port
  $mysql --datadir="$PWD/$port" --port=$port --socket="$PWD/$port.sock" --init-file="$PWD/init.sql" &
done
for port in 7017 7018; do
  mkdir $port
  mongod --dbpath $port --port $port --bind_ip_all --nounixsocket --logpath $port.log &
done
wait`

// mongoRoundTrip stores a document and reads it back.
const mongoRoundTrip = `import pymongo, sys
items = pymongo.MongoClient(sys.argv[1], serverSelectionTimeoutMS=10000).shop.items
print(items.find_one(items.insert_one({"n": 42}).inserted_id)["n"])`

// TestDatabases queries MySQL, whose server speaks first, and MongoDB with their own clients, from the same and from another cluster.
func TestDatabases(t *testing.T) {
	t.Parallel()
	tools := filepath.Join(filepath.Dir(fetchedTool(t, "databases.sh", "databases/complete")), "bin")
	d := up(t, "--clusters", "2", "--no-app")
	d.apply(t, "west", exportedService("declared", "{name: mysql, port: 7306}", "{name: mongo, port: 7017}")+
		exportedService("well-known", "{port: 3306}")+exportedService("sql", "{port: 7307}")+exportedService("documents", "{port: 7018}"))
	servers := d.workload(t, "west", "", "--name", "servers", "-n", "shop", "--label", "app=servers",
		"--", "sh", "-c", databaseServers, "sh", tools, t.TempDir())
	clients := d.clientPods(t, "west", "east")

	mysql := func(host, port string) []string {
		return []string{filepath.Join(tools, "mysql"), "--no-defaults", "--host", host, "--port", port, "--user=app", "--password=secret",
			"--connect-timeout=10", "--skip-column-names", "--execute", "SELECT 6 * 7"}
	}
	mongo := func(host, port string) []string {
		return []string{filepath.Join(tools, "python"), "-I", "-c", mongoRoundTrip, host + ":" + port}
	}
	for _, tc := range []struct {
		name, service, port string
		client              func(host, port string) []string
	}{
		{"mysql", "declared", "7306", mysql},
		{"mongo", "declared", "7017", mongo},
		{"undeclared MySQL on its well-known port", "well-known", "3306", mysql},
		{"undeclared MySQL on another port", "sql", "7307", mysql},
		{"undeclared MongoDB on another port", "documents", "7018", mongo},
	} {
		for cluster, from := range clients {
			t.Run(tc.name+" from "+cluster, func(t *testing.T) {
				eventually(t, 2*time.Minute, func() string { // includes the initialization of MySQL's data directory
					if got, err := from.run(t, tc.client(from.host(tc.service), tc.port)); err != nil || got != "42\n" {
						return fmt.Sprintf("got %q (error: %v), want 42\nservers: %s", got, err, tail(servers.output(), 20))
					}
					return ""
				})
			})
		}
	}
}
