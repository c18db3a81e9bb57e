"""Writes the CycloneDX SBOM of a release archive: sbom.py ARCHIVE OUTPUT, with SYFT and VERSION set.

Syft reads the Go modules from the binaries. It cannot see the npm packages of the embedded dashboard, or where Envoy
came from, so it is also given the files that pin those.
"""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

root = pathlib.Path(__file__).resolve().parents[2]
archive, output = sys.argv[1:]
with tempfile.TemporaryDirectory() as tree:
    shutil.unpack_archive(archive, tree)
    shutil.copy(root / "dashboard/web/package-lock.json", tree)
    if os.path.exists(f"{tree}/libexec/isthmus/envoy"):
        shutil.copy(root / "hack/envoy-requirements.txt", tree)
    scan = subprocess.run(
        [os.environ["SYFT"], "scan", f"dir:{tree}", "--output", "cyclonedx-json",
         "--source-name", "isthmus", "--source-version", os.environ["VERSION"]],
        env={**os.environ, "SYFT_CHECK_FOR_APP_UPDATE": "false", "SYFT_FILE_METADATA_SELECTION": "none"},
        stdout=subprocess.PIPE, check=True)

# These fields are optional, and differ on every run.
sbom = json.loads(scan.stdout)
del sbom["serialNumber"], sbom["metadata"]["timestamp"]
sbom["metadata"]["component"]["bom-ref"] = "isthmus"
pathlib.Path(output).write_text(json.dumps(sbom, indent=1) + "\n")
