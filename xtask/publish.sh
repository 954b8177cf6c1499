#!/usr/bin/env bash
# Pushes and signs what `cargo xtask release --no-push` has built.
#
#   publish.sh [--plain-http] [--key FILE | --keyless] REGISTRY DIRECTORY
#
# DIRECTORY is the one with RELEASE.md. The script needs skopeo, Helm and a login to the registry, and cosign to
# sign. It is a script and no task of `cargo xtask`, because Cargo would run the build scripts of all dependencies,
# and those must not see a credential.
set -euo pipefail

usage() {
    echo "usage: $0 [--plain-http] [--key FILE | --keyless] REGISTRY DIRECTORY" >&2
    exit 2
}

temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT

is_signed=false
skopeo_options=() helm_options=() registry_options=() signing_options=(--yes)
while (($# > 2)); do
    case $1 in
    --plain-http)
        skopeo_options=(--dest-tls-verify=false) helm_options=(--plain-http) registry_options=(--allow-http-registry)
        ;;
    --keyless) is_signed=true ;;
    --key)
        # These empty settings keep a private release out of Sigstore's public log.
        cosign signing-config create --out "$temporary/signing-config.json"
        cosign trusted-root create --out "$temporary/trusted-root.json"
        signing_options+=(--key "$2" --signing-config "$temporary/signing-config.json")
        signing_options+=(--trusted-root "$temporary/trusted-root.json")
        is_signed=true
        shift
        ;;
    *) usage ;;
    esac
    shift
done
(($# == 2)) || usage
registry=${1%/} files=${2%/}
version=${files##*/}
images=$files-images

# record NAME DIGEST: signs what was pushed, and lists it in the format of sha256sum, for attestations.
record() {
    if $is_signed; then
        cosign sign "${signing_options[@]}" "${registry_options[@]}" "$1@$2"
    fi
    echo "${2#sha256:}  $1" >>"$images/PUSHED"
}

(cd "$files" && sha256sum --check --quiet SHA256SUMS)
: >"$images/PUSHED"

for image in "zabra:$version" "zabra:$version-shell" "zabra-operator:$version"; do
    # RELEASE.md has the digests, so they must not change on the way.
    skopeo copy --all --preserve-digests --insecure-policy "${skopeo_options[@]}" --digestfile "$temporary/digest" \
        "oci:$images/${image/:/-}:$version" "docker://$registry/$image"
    record "$registry/${image%:*}" "$(<"$temporary/digest")"
done

helm push "${helm_options[@]}" "$files/zabra-operator-$version.tgz" "oci://$registry/charts" 2>&1 |
    tee "$temporary/helm-output"
record "$registry/charts/zabra-operator" "$(grep --only-matching 'sha256:[0-9a-f]\{64\}' "$temporary/helm-output")"

if $is_signed; then
    cosign sign-blob "${signing_options[@]}" --bundle "$files/SHA256SUMS.sigstore.json" "$files/SHA256SUMS"
fi
