package gossip

import (
	"encoding/json"
	"fmt"

	"github.com/hashicorp/memberlist"
)

// Meta is the metadata that a node advertises to its peers.
type Meta struct {
	// ClusterID is the ID of the node's cluster, or "" if it has none yet.
	ClusterID string `json:"c,omitempty"`
	// HTTPAddress is the address of the node's HTTP API.
	HTTPAddress string `json:"h,omitempty"`
	// BootstrapExpect is the node's --bootstrap-expect value. Zero means that it waits to join an
	// existing cluster.
	BootstrapExpect int `json:"e,omitempty"`
	// BootstrapUndecided is true until a new node has decided whether to bootstrap a cluster or
	// join one.
	BootstrapUndecided bool `json:"f,omitempty"`
	// Draining is true while the node moves its agents to other nodes and accepts no new agents.
	Draining bool `json:"d,omitempty"`
}

// wireMeta is the metadata that memberlist sends along with a node's name and IP address. Decoding
// skips unknown fields, so that newer versions of Orrery can add fields.
type wireMeta struct {
	Meta Meta `json:"m"`
	// HostnameAddress is the host:port of the cluster port if the node advertises a host name. It
	// is "" if the node advertises an IP address.
	HostnameAddress string `json:"a,omitempty"`
}

// encode serializes the metadata. It checks the size, because memberlist panics if its limit is
// exceeded. It leaves room for the fields that can change while the node runs.
func (m wireMeta) encode() ([]byte, error) {
	const maxAddressBytes = memberlist.MetaMaxSize - 100
	encoded, err := json.Marshal(m)
	if len(m.HostnameAddress+m.Meta.HTTPAddress) > maxAddressBytes || len(encoded) > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("the advertised addresses are too long: %q and %q must fit in %d bytes together",
			m.HostnameAddress, m.Meta.HTTPAddress, maxAddressBytes)
	}
	return encoded, err
}

// decodeWireMeta is the inverse of encode.
func decodeWireMeta(b []byte) (m wireMeta, err error) {
	err = json.Unmarshal(b, &m)
	return m, err
}
