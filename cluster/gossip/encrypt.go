package gossip

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/cluster/port"
)

// An encrypted packet consists of a version byte, a 12-byte random nonce, the ciphertext and a
// 16-byte authentication tag.
const (
	packetVersion      = port.NodeProtocol // a node drops packets of any other version
	encryptionOverhead = 1 + 12 + 16
)

// packetHeader returns the first byte of every packet, which is authenticated but not encrypted.
func packetHeader() []byte { return []byte{packetVersion} }

var errDecrypt = errors.New("the packet was not encrypted with a known cluster key")

// encryptPacket encrypts a packet with the first key.
func encryptPacket(keys [][]byte, packet []byte) ([]byte, error) {
	if len(keys) == 0 {
		return nil, errors.New("no key is available to encrypt packets")
	}
	aead, err := newAEAD(keys[0])
	if err != nil {
		return nil, err
	}

	encrypted := append(make([]byte, 0, encryptionOverhead+len(packet)), packetHeader()...)
	return aead.Seal(encrypted, nil, packet, packetHeader()), nil
}

// decryptPacket tries each key in turn and returns the decrypted packet.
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
