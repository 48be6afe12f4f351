package port

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxHelloBytes is the largest hello in bytes, without its length. maxHelloFieldBytes bounds each text
// in it.
const (
	maxHelloBytes      = 2048
	maxHelloFieldBytes = 255
)

// hello is what each side says first, the one who has connected before the other: two
// bytes of length, most significant first, and this as JSON. Unknown fields are
// ignored.
type hello struct {
	NodeID    string `json:"node"`
	ClusterID string `json:"cluster,omitempty"`
	Version   string `json:"version,omitempty"`
	// NodeProtocolVersion is the sender's NodeProtocol. Builds with protocol 1 omit it.
	NodeProtocolVersion int `json:"protocol,omitempty"`
	// Address is the sender's advertised cluster address.
	Address string `json:"address,omitempty"`
	// StartedUnixNano is when the sender opened its port, in Unix nanoseconds. It distinguishes clones.
	StartedUnixNano int64 `json:"started,omitempty"`
	// WantNodeID is the node ID that the dialer expects to reach; empty means any node.
	WantNodeID string `json:"want,omitempty"`
	// RejectReason says why there will be no connection, as one of the refusals; empty
	// means that there is one.
	RejectReason string `json:"refused,omitempty"`
}

// Refusals that a hello may carry.
const (
	rejectForeignCluster = "foreign_cluster"
	rejectWrongNode      = "wrong_node"
	rejectBusy           = "busy"
	rejectStopping       = "stopping"
)

var errMalformedHello = errors.New("malformed hello")

// writeHello sends a hello.
func writeHello(w io.Writer, h hello) error {
	body, err := json.Marshal(h)
	if err != nil {
		return err
	}
	if len(body) > maxHelloBytes {
		return fmt.Errorf("%w: %d bytes, at most %d are allowed", errMalformedHello, len(body), maxHelloBytes)
	}
	frame := binary.BigEndian.AppendUint16(nil, uint16(len(body))) //nolint:gosec // bounded above
	_, err = w.Write(append(frame, body...))
	return err
}

// readHello reads no byte behind the hello, and never more than maxHelloBytes.
func readHello(r io.Reader) (hello, error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return hello{}, err
	}
	n := binary.BigEndian.Uint16(size[:])
	if n > maxHelloBytes {
		return hello{}, fmt.Errorf("%w: %d bytes, at most %d are allowed", errMalformedHello, n, maxHelloBytes)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return hello{}, err
	}
	var h hello
	if err := json.Unmarshal(body, &h); err != nil {
		return hello{}, fmt.Errorf("%w: %w", errMalformedHello, err)
	}
	for _, s := range []string{h.NodeID, h.ClusterID, h.Version, h.Address, h.WantNodeID, h.RejectReason} {
		if len(s) > maxHelloFieldBytes || !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) {
			return hello{}, fmt.Errorf("%w: a name is too long or contains control characters", errMalformedHello)
		}
	}
	if h.NodeID == "" {
		return hello{}, fmt.Errorf("%w: no node id", errMalformedHello)
	}
	return h, nil
}
