package gossip

import (
	"errors"
	"fmt"

	"github.com/hashicorp/memberlist"
)

// Meta is what a node tells about itself.
type Meta struct {
	// ClusterID is the id of the cluster that the node belongs to; "" while it belongs to
	// none.
	ClusterID string `msg:"c,omitempty"`
	// HTTPAddress is where its API is.
	HTTPAddress string `msg:"h,omitempty"`
	// Version is that of its program.
	Version string `msg:"v,omitempty"`
	// BootstrapExpect is how many new nodes it wants to begin a cluster with; zero means that it
	// waits for a cluster that is there.
	BootstrapExpect int `msg:"e,omitempty"`
	// BootstrapUndecided is true while the node is new and it is undecided whether it begins a
	// cluster or joins one.
	BootstrapUndecided bool `msg:"f,omitempty"`
	// Draining is true while it gives its agents away and takes no new ones.
	Draining bool `msg:"d,omitempty"`
}

// wireMeta is what goes over the wire beside a node's name and its IP address. Fields that
// another version has added are skipped.
type wireMeta struct {
	Meta Meta `msg:"m"`
	// HostnameAddress is the cluster port when it is known by a name, "" when the IP address
	// says it.
	HostnameAddress string `msg:"a,omitempty"`
}

// maxWireMetaBytes is what memberlist carries; it panics on more.
const maxWireMetaBytes = memberlist.MetaMaxSize

// encode returns the metadata in at most maxWireMetaBytes bytes. It omits the version if necessary.
func (m wireMeta) encode() ([]byte, error) {
	b, err := m.MarshalMsg(nil)
	if err == nil && len(b) > maxWireMetaBytes {
		m.Meta.Version = ""
		b, err = m.MarshalMsg(nil)
	}
	if err != nil {
		return nil, fmt.Errorf("encode what this node tells about itself: %w", err)
	}
	if len(b) > maxWireMetaBytes {
		return nil, fmt.Errorf("the addresses to advertise are too long: %q and %q must fit into %d bytes together", m.HostnameAddress, m.Meta.HTTPAddress, maxWireMetaBytes-80)
	}
	return b, nil
}

// decodeWireMeta decodes untrusted metadata from the network.
func decodeWireMeta(b []byte) (wireMeta, error) {
	var m wireMeta
	if len(b) > maxWireMetaBytes {
		return m, errors.New("too long")
	}
	if _, err := m.UnmarshalMsg(b); err != nil {
		return wireMeta{}, fmt.Errorf("decode what a node tells about itself: %w", err)
	}
	return m, nil
}
