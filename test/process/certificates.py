# SPDX-License-Identifier: Apache-2.0
"""Certificates made for a test by openssl: an authority, and files of those for whom it vouches."""
import ssl
import subprocess
import time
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
              days: int = 30, issuer: Optional[Pair] = None, is_ca: bool = False) -> Pair:
        """purpose: serverAuth or clientAuth; without one it is good for both. The name is also the common name, and
        hosts may be empty. Replaces an older pair of that name."""
        pair = Pair(self.folder / f"{name}.pem", self.folder / f"{name}.key")
        request, extensions = self.folder / f"{name}.csr", self.folder / f"{name}.ext"
        values = {"subjectAltName": hosts, "extendedKeyUsage": purpose, "basicConstraints": is_ca and "CA:TRUE"}
        extensions.write_text("".join(f"{field}={value}\n" for field, value in values.items() if value))
        self.openssl("req", *self.new_key(pair.key), "-out", request, "-subj", f"/CN={name}")
        cert, key = issuer or (self.ca, self.key)
        self.openssl("x509", "-req", "-in", request, "-CA", cert, "-CAkey", key, "-CAcreateserial", "-days", days,
                     "-extfile", extensions, "-out", pair.cert)
        return pair

    def issue(self, name: str, start_s: int = -60, end_s: int = 86400, issuer: Optional[Pair] = None,
              is_ca: bool = False) -> Pair:
        """Valid between two offsets from now. The issuer is an intermediate CA, which the file does not include."""
        pair = Pair(self.folder / f"{name}.pem", self.folder / f"{name}.key")
        request, config, index = (self.folder / f"{name}.{suffix}" for suffix in ("csr", "cnf", "index"))
        extensions = ("basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign" if is_ca else
                      "subjectAltName=DNS:localhost,IP:127.0.0.1\nextendedKeyUsage=serverAuth")
        index.write_text("")
        config.write_text(f"[ca]\ndefault_ca=own\n[own]\ndatabase={index}\nserial={index}.serial\npolicy=names\n"
                          f"default_md=sha256\nx509_extensions=added\n[names]\ncommonName=supplied\n"
                          f"[added]\n{extensions}\n")
        self.openssl("req", *self.new_key(pair.key), "-out", request, "-subj", f"/CN={name}")
        start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + s)) for s in (start_s, end_s))
        cert, key = issuer or (self.ca, self.key)
        self.openssl("ca", "-batch", "-notext", "-rand_serial", "-config", config, "-outdir", self.folder, "-cert",
                     cert, "-keyfile", key, "-startdate", start, "-enddate", end, "-in", request, "-out", pair.cert)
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
