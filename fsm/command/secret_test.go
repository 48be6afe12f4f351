package command

var _ = registerSamples(
	&SetSecret{Name: "s", KeyID: "k", Ciphertext: []byte{1}},
	&DeleteSecret{Name: "s"},
	&ReencryptSecret{Namespace: "n", Name: "s", OldCiphertext: []byte{1}, KeyID: "k", Ciphertext: []byte{2}},
)
