# From 'go version -m -json' to CycloneDX 1.6.
def component($type):
  "pkg:golang/\(.Path)@\(.Version | @uri)" as $purl
  | {type: $type, "bom-ref": $purl, name: .Path, version: .Version, purl: $purl};

# The CSI driver takes the main module from the same tree.
def dependency: if .Path == "github.com/dfs-go/dfs-go" then {Path, Version: "v\($version)"} else .Replace // . end;

({Path: .Main.Path, Version: "v\($version)"} | component("application")) as $program
| [({Path: "stdlib", Version: (.GoVersion | ltrimstr("go"))}, (.Deps[] | dependency)) | component("library")] as $libraries
| {
    bomFormat: "CycloneDX", specVersion: "1.6", version: 1,
    metadata: {
      timestamp: ($time | todate),
      component: ($program + {
        name: $name,
        licenses: [{license: {id: "MIT"}}],
        hashes: [{alg: "SHA-256", content: $sha256}],
        properties: [.Settings[] | {name: "go:build:\(.Key)", value: (.Value // "")}]
      })
    },
    components: $libraries,
    dependencies: [{ref: $program.purl, dependsOn: [$libraries[].purl]}]
  }
