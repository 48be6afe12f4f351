package tokenid

import "encoding/hex"

// AgentKeyKind is the token kind of an enrolled agent's key.
const AgentKeyKind = "agent"

// idBytes is the number of bytes of a token's hash that form its ID.
const idBytes = 10

// Of returns the ID of the token with the given SHA-256 hash.
func Of(hash []byte) string { return hex.EncodeToString(hash[:min(len(hash), idBytes)]) }
