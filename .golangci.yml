# golangci-lint v2. Run it with `make lint`, or:
#   go tool -modfile=tools.mod golangci-lint run
version: "2"

run:
  timeout: 15m
  concurrency: 2
  modules-download-mode: readonly

linters:
  default: none
  enable:
    - containedctx
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - gochecknoinits
    - godot
    - govet
    - ineffassign
    - modernize
    - nilerr
    - noctx
    - promlinter
    - rowserrcheck
    - sloglint
    - sqlclosecheck
    - staticcheck
    - unparam
    - unused
    - usetesting

  settings:
    depguard:
      rules:
        # The state machine must be a function of the state and the log entry.
        # internal/layering also checks statements, and the packages that apply calls.
        apply:
          list-mode: lax
          files:
            - "**/fsm/apply*.go"
            - "!$test"
          allow:
            - github.com/orrery-io/orrery/internal/model
          deny:
            - pkg: math/rand
              desc: apply is deterministic; the leader draws and puts the number into the command
            - pkg: crypto/rand
              desc: apply is deterministic; the leader draws and puts the number into the command
            - pkg: hash/maphash
              desc: a maphash seed differs in every process
            - pkg: os
              desc: apply knows no environment, files or processes
            - pkg: net
              desc: apply speaks with nobody
            - pkg: log
              desc: apply returns what went wrong; its caller logs
            - pkg: runtime
              desc: apply may not depend on the process that runs it
            - pkg: github.com/orrery-io/orrery/internal
              desc: apply neither logs nor measures nor reads configuration; its callers do
        sql:
          list-mode: lax
          files:
            - $all
            - "!$test"
            - "!**/fsm/**"
          deny:
            - pkg: database/sql
              desc: SQL is spoken in fsm only; ask it with a query
            - pkg: modernc.org/sqlite
              desc: SQL is spoken in fsm only; ask it with a query
        everywhere:
          list-mode: lax
          files:
            - $all
          deny:
            - pkg: encoding/json/v2
              desc: still behind a flag that users of the SDKs would have to set
            - pkg: encoding/json/jsontext
              desc: still behind a flag that users of the SDKs would have to set
            - pkg: io/ioutil
              desc: use io and os
            - pkg: github.com/pkg/errors
              desc: use errors and fmt.Errorf with %w

    errcheck:
      exclude-functions:
        - (net/http.ResponseWriter).Write
        - (*database/sql.Tx).Rollback
        - fmt.Fprint(io.Writer)
        - fmt.Fprintf(io.Writer)
        - fmt.Fprintln(io.Writer)

    exhaustive:
      default-signifies-exhaustive: true

    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^print(ln)?$
          msg: use slog, or the writer of the command
        # These two count in fsm/apply*.go only, see exclusions.
        - pattern: ^time\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker|Local|LoadLocation)$
          pkg: ^time$
          msg: apply has no clock; time comes in the command
        - pattern: ^context\.(WithTimeout|WithTimeoutCause|WithDeadline|WithDeadlineCause)$
          pkg: ^context$
          msg: apply has no clock; time comes in the command

    sloglint:
      static-msg: true
      key-naming-case: snake
      msg-style: lowercased

    staticcheck:
      # The defaults of the standalone staticcheck command.
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]

    usetesting:
      context-background: true
      context-todo: true
      os-temp-dir: true

  exclusions:
    generated: lax
    presets:
      - std-error-handling
    paths:
      - _gen\.go$
      - _gen_test\.go$
    rules:
      # A clock is forbidden in the state machine, not elsewhere.
      - path-except: fsm/apply[^/]*\.go$
        linters: [forbidigo]
        text: apply has no clock
      - path: _test\.go$
        linters: [forbidigo]
        text: apply has no clock
      # Tests close what they opened and talk to loopback; t.Context ends too
      # early for what a cleanup does.
      - path: _test\.go$
        linters: [errcheck, noctx, unparam, containedctx]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable:
    - gofumpt
  settings:
    gofumpt:
      module-path: github.com/orrery-io/orrery
      extra-rules: false
  exclusions:
    generated: lax
    paths:
      - _gen\.go$
      - _gen_test\.go$
