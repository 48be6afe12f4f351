package buildinfo

import (
	"runtime/debug"
	"sync"
)

const (
	modulePath = "github.com/orrery-io/orrery"
	// sourceVersion is the release that this source tree is based on. Change it together with the
	// SDKs' versions.
	sourceVersion = "v0.3.0"
)

// Version returns the version of Orrery's module that the go command recorded: a tag, or a
// pseudo-version that names the commit. This also works in a program that embeds Orrery. If no
// version was recorded, as in a build from a source archive, the result is like "v0.3.0+devel".
var Version = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return versionOf(info)
})

func versionOf(info *debug.BuildInfo) string {
	for _, module := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if module.Path != modulePath {
			continue
		}
		if module.Replace != nil {
			module = module.Replace
		}
		if module.Version != "" && module.Version != "(devel)" {
			return module.Version
		}
	}
	return sourceVersion + "+devel"
}
