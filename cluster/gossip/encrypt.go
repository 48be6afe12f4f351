package gossip

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/cluster/port"
)

// A sealed packet is this byte, 12 random bytes, the ciphertext and a tag of 16.
const (
	packetVersion      = port.NodeProtocol // so that packets from incompatible nodes are dropped
	encryptionOverhead = 1 + 12 + 16
)

// packetHeader is what every packet begins with; it is authenticated too.
func packetHeader() []byte { return []byte{packetVersion} }

var errDecrypt = errors.New("the packet is no packet of a node with the same cluster key")

// encryptPacket encrypts a packet under the first key.
func encryptPacket(keys [][]byte, packet []byte) ([]byte, error) {
	if len(keys) == 0 {
		return nil, errors.New("there is no key to seal packets with")
	}
	aead, err := newAEAD(keys[0])
	if err != nil {
		return nil, err
	}
	out := append(make([]byte, 0, encryptionOverhead+len(packet)), packetHeader()...)
	return aead.Seal(out, nil, packet, packetHeader()), nil
}

// decryptPacket decrypts a packet with whichever key fits.
func decryptPacket(keys [][]byte, packet []byte) ([]byte, error) {
	if len(packet) < encryptionOverhead || packet[0] != packetVersion {
		return nil, errDecrypt
	}
	for _, key := range keys {
		aead, err := newAEAD(key)
		if err != nil {
			return nil, err
		}
		if plain, err := aead.Open(nil, nil, packet[1:], packetHeader()); err == nil {
			return plain, nil
		}
	}
	return nil, errDecrypt
}

func newAEAD(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("gossip key: %w", err)
	}
	return cipher.NewGCMWithRandomNonce(block)
}
