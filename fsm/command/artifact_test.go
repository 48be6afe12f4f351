package command

var _ = registerSamples(
	&StartUpload{Upload: "u", Digest: "sha256:00", Name: "app.tar", Size: 3, Retention: 1, QuotaBytes: 9},
	&AppendUpload{Upload: "u", Digest: "sha256:00", Offset: 1, Data: []byte("abc")},
	&DeleteArtifact{Name: "u"},
	&ExpireArtifact{Name: "u", ExpiresAt: 1, KeepUntil: 2},
)
