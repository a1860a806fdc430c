package packages

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// cable connects the network namespace $1 to the bridge, with the address $2.
const cable = `ip netns add $1
ip link add cable-$1 master switch up type veth peer name eth0 netns $1
ip -n $1 address add $2/24 dev eth0
ip -n $1 link set eth0 up
ip -n $1 link set lo up`

type service struct {
	Image       string
	Environment map[string]string
	Healthcheck struct{ Test []string }
	Volumes     []struct{ Source, Target string }
	Ports       []struct {
		HostIP string `json:"host_ip"`
	}
}

// TestCompose lets Docker Compose read the file, and takes the place of the engine: each service gets the image as its
// root, its volumes and a network namespace. The second set of containers must have the data of the first.
func TestCompose(t *testing.T) {
	file, archive := release(t, "compose.yaml"), release(t, "mainstay-*-linux-amd64.image.tar")
	if !harness.Inside(t) {
		return
	}
	useTools(t)
	var project struct{ Services map[string]service }
	check(t, json.Unmarshal([]byte(must(t, exec.Command("docker-compose", "--file", file, "config", "--format=json"))), &project))
	image := read(t, archive)
	config, err := image.ConfigFile()
	check(t, err)

	must(t, exec.Command("sh", "-ec", "mount -t tmpfs none /run; ip link add name switch up type bridge"))
	hosts := []string{"127.0.0.1 localhost"}
	for name, service := range project.Services {
		if service.Image != "mainstay:"+version(t) || len(service.Ports) != 1 || service.Ports[0].HostIP != "127.0.0.1" {
			t.Errorf("%s is %+v", name, service)
		}
		address := fmt.Sprint("10.0.0.", len(hosts))
		hosts = append(hosts, address+" "+name)
		must(t, exec.Command("sh", "-ec", cable, "sh", name, address))
	}
	volumes := t.TempDir()
	for _, round := range []string{"new", "recreated"} {
		t.Run(round, func(t *testing.T) {
			roots := map[string]string{}
			in := func(name string, words ...string) *exec.Cmd {
				cmd := exec.Command("nsenter", append([]string{"--net=/run/netns/" + name, "chroot", roots[name]}, words...)...)
				cmd.Env = slices.Clone(config.Config.Env)
				for key, value := range project.Services[name].Environment {
					cmd.Env = append(cmd.Env, key+"="+value)
				}
				return cmd
			}
			for name, service := range project.Services {
				roots[name] = extract(t, image)
				addLibraries(t, roots[name], "usr/local/bin/mainstay")
				write(t, filepath.Join(roots[name], "etc/hosts"), strings.Join(hosts, "\n")+"\n")
				for _, volume := range service.Volumes {
					from, to := filepath.Join(volumes, volume.Source), filepath.Join(roots[name], volume.Target)
					must(t, exec.Command("mkdir", "-p", from))
					check(t, syscall.Mount(from, to, "", syscall.MS_BIND, ""))
					t.Cleanup(func() { _ = syscall.Unmount(to, syscall.MNT_DETACH) })
				}
				if len(roots) == 1 && in(name, service.Healthcheck.Test[1:]...).Run() == nil {
					t.Error("the health check passes without a member")
				}
				start(t, in(name, config.Config.Cmd...))
			}
			for name, service := range project.Services {
				insist(harness.Context(t, limit), t, func() error { return in(name, service.Healthcheck.Test[1:]...).Run() })
			}
			must(t, in("m1", "mainstay", "put", round, "yes"))
			if value := must(t, in("m3", "mainstay", "get", "new")); strings.TrimSpace(value) != "yes" {
				t.Errorf("the value is %q", value)
			}
		})
	}
}
