package model

import "encoding/hex"

// AgentKeyKind is the Token.Kind of an enrolled agent's key.
const AgentKeyKind = "agent"

// tokenIDBytes is the number of bytes of a token's hash that form its ID.
const tokenIDBytes = 10

// TokenID returns the ID of the token with the given SHA-256 hash.
func TokenID(hash []byte) string { return hex.EncodeToString(hash[:min(len(hash), tokenIDBytes)]) }
