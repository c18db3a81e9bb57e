"""Writes the CycloneDX SBOM of a release archive: sbom.py ARCHIVE OUTPUT, with SYFT and VERSION set.

Syft reads the Go modules from the binaries. It cannot see the npm packages of the embedded dashboard, so it is also
given their lock file. Envoy's component comes from envoy.py, which knows the binary's source.
"""

import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

root = pathlib.Path(__file__).resolve().parents[2]


def envoy_component(binary):
    digest = hashlib.sha256(binary.read_bytes()).hexdigest()
    for record in root.glob(".cache/cross/*/envoy.json"):
        component = json.loads(record.read_text())
        if component["hashes"][0]["content"] == digest:
            return component
    sys.exit("sbom: error: the archive's Envoy is not the one that was checked\nsbom: hint: run make release again")


archive, output = sys.argv[1:]
with tempfile.TemporaryDirectory() as tree:
    shutil.unpack_archive(archive, tree)
    shutil.copy(root / "dashboard/web/package-lock.json", tree)
    envoy = pathlib.Path(tree, "libexec/isthmus/envoy")
    added = []
    if envoy.exists():
        added.append(envoy_component(envoy))
        envoy.unlink()  # so that Syft cannot list it again, without its source
    scan = subprocess.run(
        [os.environ["SYFT"], "scan", f"dir:{tree}", "--output", "cyclonedx-json",
         "--source-name", "isthmus", "--source-version", os.environ["VERSION"]],
        env={**os.environ, "SYFT_CHECK_FOR_APP_UPDATE": "false", "SYFT_FILE_METADATA_SELECTION": "none"},
        stdout=subprocess.PIPE, check=True)

# These fields are optional, and differ on every run.
sbom = json.loads(scan.stdout)
del sbom["serialNumber"], sbom["metadata"]["timestamp"]
sbom["metadata"]["component"]["bom-ref"] = "isthmus"
sbom["components"] += added
pathlib.Path(output).write_text(json.dumps(sbom, indent=1) + "\n")
