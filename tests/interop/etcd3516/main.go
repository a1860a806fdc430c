// Command etcd3516 is the server of Debian 13. Clusters that were born on it have gaps in their database, and it checks
// fewer permissions than later releases.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
