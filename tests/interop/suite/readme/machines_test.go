package readme

import (
	"os/exec"
	"testing"
)

// network makes four machines: each has a network namespace and a directory.
const network = `
mount -t tmpfs none /run
ip link add name switch type bridge
ip address add 10.0.0.254/24 dev switch
ip link set switch up
for n in 1 2 3 4; do
  mkdir -p 10.0.0.$n/etc/default 10.0.0.$n/var/lib/mainstay
  ip netns add 10.0.0.$n
  ip link add cable$n type veth peer name eth0 netns 10.0.0.$n
  ip link set cable$n master switch up
  ip -n 10.0.0.$n address add 10.0.0.$n/24 dev eth0
  ip -n 10.0.0.$n link set eth0 up
  ip -n 10.0.0.$n link set lo up
done
`

// remote has ssh and scp, which reach these machines, and systemctl, which starts the program with the variables from the
// unit's environment file.
const remote = `
ssh() (host=${1#root@}; shift; cd $host; env -u MAINSTAY_CERTS_DIR -u MAINSTAY_ENDPOINTS nsenter --net=/run/netns/$host bash -ec "$*")
scp() { local to=${*: -1}; to=${to#root@}; cp "${@:1:$#-1}" "${to%%:*}/${to#*:}"; }
chown() { :; }
systemctl() {
  [ $1 != enable ] || return 0
  if [ -f pid ]; then
    { kill $(cat pid) && kill -CONT $(cat pid); } 2> /dev/null || :
    # The ports stay open until the last thread has ended.
    while grep -qs '^State:[^Z]*$' /proc/$(cat pid)/task/*/status; do sleep 0.05; done
    rm pid
  fi
  [ $1 = restart ] || return 0
  (set -a; . etc/default/mainstay; exec mainstay server $MAINSTAY_ARGS) >> log 2>&1 < /dev/null &
  echo $! > pid
}
export -f chown systemctl
`

// proveIsolation ends the test unless the addresses of the manual can reach no real machine.
func proveIsolation(t *testing.T) {
	if routes, err := exec.Command("ip", "route", "show").CombinedOutput(); err != nil || len(routes) > 0 {
		t.Fatalf("this is not a network namespace of its own: %v %s", err, routes)
	}
}
