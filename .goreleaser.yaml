# Run GoReleaser through scripts/release/goreleaser.sh. See docs/internals/releasing.md.
version: 2
project_name: orrery

before:
  hooks:
    - scripts/release/version.sh {{ if not .IsSnapshot }}{{ .Version }}{{ end }}
    - scripts/release/manuals.sh "{{ .Env.ASSETS }}"
    - scripts/release/notices.sh "{{ .Env.ASSETS }}"

snapshot:
  version_template: "{{ .Env.VERSION }}"

builds:
  - &build
    id: orrery
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64]
    tool: '{{ envOrDefault "BUILD_TOOL" "go" }}'
    env: [CGO_ENABLED=0]
    flags: [-trimpath, -buildvcs=false]
    ldflags: -s -w -X github.com/orrery-io/orrery/cli.releaseVersion=v{{ .Version }}
    mod_timestamp: "{{ .CommitTimestamp }}"
  - {<<: *build, id: relay, dir: sdk/relay, binary: orrery-relay, ldflags: -s -w}

# Every file has a fixed owner, mode and time, so that the output does not depend on the checkout.
archives:
  - formats: [tar.gz]
    format_overrides:
      - {goos: windows, formats: [zip]}
    builds_info: {owner: root, group: root, mode: 0755, mtime: "{{ .CommitDate }}"}
    files:
      - src: LICENSE
        info: &file {owner: root, group: root, mode: 0644, mtime: "{{ .CommitDate }}"}
      - {src: "{{ .Env.ASSETS }}/NOTICES", strip_parent: true, info: *file}
      - {src: README.md, info: *file}
      - {src: CHANGELOG.md, info: *file}
      - {src: deploy/systemd/*, dst: systemd, info: *file}
      - {src: "{{ .Env.ASSETS }}/completions/*", dst: completions, info: *file}
      - {src: "{{ .Env.ASSETS }}/man/*", dst: man, info: *file}

nfpms:
  - formats: [deb, rpm]
    ids: [orrery]
    description: |-
      Job orchestrator in one binary
      Contains the Orrery node, agent and command-line client.
    homepage: https://github.com/orrery-io/orrery
    maintainer: Orrery contributors
    license: MIT
    section: admin
    mtime: "{{ .CommitDate }}"
    recommends: [ca-certificates]
    rpm: {buildhost: localhost}
    overrides:
      deb: {dependencies: [passwd]}
      rpm: {dependencies: [/usr/sbin/useradd]}
    scripts:
      postinstall: deploy/packages/postinstall.sh
      preremove: deploy/packages/preremove.sh
    contents:
      - {dst: /etc/orrery, type: dir, file_info: {mode: 0755}}
      - src: LICENSE
        dst: /usr/share/doc/orrery/copyright
        file_info: &mode {mode: 0644}
      - {src: "{{ .Env.ASSETS }}/NOTICES", dst: /usr/share/doc/orrery/NOTICES, file_info: *mode}
      - {src: deploy/systemd/*, dst: /usr/lib/systemd/system/, file_info: *mode}
      - {src: "{{ .Env.ASSETS }}/man/*", dst: /usr/share/man/man1/, file_info: *mode}
      - {src: "{{ .Env.ASSETS }}/completions/orrery.bash", dst: /usr/share/bash-completion/completions/orrery, file_info: *mode}
      - {src: "{{ .Env.ASSETS }}/completions/orrery.fish", dst: /usr/share/fish/vendor_completions.d/orrery.fish, file_info: *mode}
      - {src: "{{ .Env.ASSETS }}/completions/orrery.zsh", dst: /usr/share/zsh/vendor-completions/_orrery, file_info: *mode, packager: deb}
      - {src: "{{ .Env.ASSETS }}/completions/orrery.zsh", dst: /usr/share/zsh/site-functions/_orrery, file_info: *mode, packager: rpm}

sboms:
  - artifacts: binary
    documents: ['{{ trimsuffix .Binary ".exe" }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}.cdx.json']
    cmd: bash
    env: ["SYFT={{ .Env.SYFT }}"]
    args: ["{{ .Env.PWD }}/scripts/release/sbom.sh", $artifact, $document, "{{ .Version }}"]

checksum:
  name_template: SHA256SUMS

changelog: {disable: true} # CHANGELOG.md is written by hand
release: {disable: true} # see scripts/release/publish.sh
