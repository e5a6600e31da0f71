# SPDX-License-Identifier: Apache-2.0
"""Certificates made for a test by openssl: an authority, and files of those for whom it vouches."""
import ssl
import subprocess
from pathlib import Path
from typing import NamedTuple, Optional

from programs import needs


class Pair(NamedTuple):
    cert: Path
    key: Path


class Authority:
    def __init__(self, folder: Path, name: str = "authority"):
        self.folder = folder / name
        self.folder.mkdir()
        self.ca, self.key = self.folder / "ca.pem", self.folder / "ca.key"
        self.openssl("req", "-x509", *self.new_key(self.key), "-out", self.ca, "-subj", f"/CN={name}", "-days", "2",
                     "-addext", "basicConstraints=critical,CA:TRUE", "-addext", "keyUsage=critical,keyCertSign")

    @staticmethod
    def openssl(*words: object) -> None:
        subprocess.run([needs("openssl"), *map(str, words)], check=True, capture_output=True)

    @staticmethod
    def new_key(path: Path) -> tuple:
        return "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", path

    def vouch(self, name: str, purpose: str = "", hosts: str = "DNS:localhost,IP:127.0.0.1",
              days: int = 30) -> Pair:
        """purpose: serverAuth or clientAuth; without one it is good for both. Replaces an older pair of that name."""
        pair = Pair(self.folder / f"{name}.pem", self.folder / f"{name}.key")
        request, extensions = self.folder / f"{name}.csr", self.folder / f"{name}.ext"
        extensions.write_text(f"subjectAltName={hosts}\n" + (f"extendedKeyUsage={purpose}\n" if purpose else ""))
        self.openssl("req", *self.new_key(pair.key), "-out", request, "-subj", f"/CN={name}")
        self.openssl("x509", "-req", "-in", request, "-CA", self.ca, "-CAkey", self.key, "-CAcreateserial",
                     "-days", days,
                     "-extfile", extensions, "-out", pair.cert)
        return pair


class Visitor:
    """A client that believes an authority, and may have a certificate of his own."""

    def __init__(self, believed: Authority, pair: Optional[Pair] = None):
        self.context = ssl.create_default_context(cafile=str(believed.ca))
        self.redis = {"ssl": True, "ssl_ca_certs": str(believed.ca), "ssl_check_hostname": True}
        self.words = ["--tls", "--tls-ca", believed.ca]  # for quipu
        if pair:
            self.context.load_cert_chain(pair.cert, pair.key)
            self.redis.update(ssl_certfile=str(pair.cert), ssl_keyfile=str(pair.key))
            self.words += ["--tls-cert", pair.cert, "--tls-key", pair.key]
