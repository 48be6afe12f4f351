// Package tokenid identifies issued tokens without their secrets. Unlike package token, it uses no
// files or randomness, so the state machine can import it.
package tokenid
