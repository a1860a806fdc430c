package starter

import (
	"cmp"
	"strings"
)

// Member has the settings that tell a member of etcd or Mainstay from the others.
type Member struct {
	// Name may be empty, if the member is to find it by itself.
	Name, DataDir string
	// Addr and PeerAddr are where it listens for clients and for members, each as HOST:PORT.
	Addr, PeerAddr string
	// Front and PeerFront, if not empty, are advertised in their place.
	Front, PeerFront string
	// HasTLS and HasPeerTLS choose the schemes of the URLs. The flags for certificates are the caller's.
	HasTLS, HasPeerTLS bool
}

// NewMember returns a member whose ports are reserved until the owner ends.
func NewMember(owner Owner, name, dataDir string) Member {
	return Member{Name: name, DataDir: dataDir, Addr: KeepAddress(owner), PeerAddr: KeepAddress(owner)}
}

// WithTLS returns the member with or without TLS at both ports.
func (m Member) WithTLS(hasTLS bool) Member {
	m.HasTLS, m.HasPeerTLS = hasTLS, hasTLS
	return m
}

func url(hasTLS bool, address string) string {
	if hasTLS {
		return "https://" + address
	}
	return "http://" + address
}

// URL returns the advertised URL for clients.
func (m Member) URL() string { return url(m.HasTLS, cmp.Or(m.Front, m.Addr)) }

// PeerURL returns the advertised URL for members.
func (m Member) PeerURL() string { return url(m.HasPeerTLS, cmp.Or(m.PeerFront, m.PeerAddr)) }

// Entry returns the member's part of --initial-cluster.
func (m Member) Entry() string { return m.Name + "=" + m.PeerURL() }

// Flags returns the flags for the settings, and then the given ones.
func (m Member) Flags(more ...string) []string {
	flags := []string{
		"--data-dir=" + m.DataDir,
		"--listen-client-urls=" + url(m.HasTLS, m.Addr), "--advertise-client-urls=" + m.URL(),
		"--listen-peer-urls=" + url(m.HasPeerTLS, m.PeerAddr), "--initial-advertise-peer-urls=" + m.PeerURL(),
	}
	if m.Name != "" {
		flags = append(flags, "--name="+m.Name)
	}
	return append(flags, more...)
}

// FlagsAlone is [Member.Flags] for the only member of a cluster.
func (m Member) FlagsAlone(more ...string) []string {
	return append(m.Flags(InitialCluster(m)), more...)
}

// InitialCluster returns the flag that lists these members.
func InitialCluster[M interface{ Entry() string }](members ...M) string {
	var entries []string
	for _, m := range members {
		entries = append(entries, m.Entry())
	}
	return "--initial-cluster=" + strings.Join(entries, ",")
}
