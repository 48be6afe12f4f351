// Package secret encrypts the secrets of namespaces and masks their values in output.
//
//	keyring.go  the key file, encryption and decryption
//	mask.go     finding and replacing values in text, bytes and JSON
//	stream.go   masking bytes that arrive in chunks
package secret
