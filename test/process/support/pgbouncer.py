# SPDX-License-Identifier: Apache-2.0
"""A private PgBouncer that pools transactions, on a Unix socket."""
import signal
import subprocess

from programs import needs
from support.ledger import Postgres
from waiting import eventually

PORT = 6432


class PgBouncer:
    """Serves `database` under the name `billing`. It keeps its files in the folder of `server`."""

    def __init__(self, server: Postgres, database):
        self.server = server
        self.location = f"postgresql://quipu@/billing?host={server.folder}&port={PORT}"
        (server.folder / "users.txt").write_text('"quipu" ""\n')
        self.configure(database)
        self.process = subprocess.Popen([needs("pgbouncer"), "--quiet", "pgbouncer.ini"], cwd=server.folder,
                                        **server.account)
        eventually(lambda: self.command("SHOW VERSION"), 10, "PgBouncer accepts connections")

    def configure(self, database):
        (self.server.folder / "pgbouncer.ini").write_text(
            f"[databases]\nbilling = host={database.server.folder} port={database.server.port} dbname={database.name}\n"
            f"[pgbouncer]\nunix_socket_dir = {self.server.folder}\nlisten_port = {PORT}\npool_mode = transaction\n"
            "auth_type = trust\nauth_file = users.txt\nadmin_users = quipu\n")

    def command(self, text):
        console = self.location.replace("/billing?", "/pgbouncer?")
        return subprocess.run([self.server.programs / "psql", "-X", console, "-c", text], capture_output=True,
                              env={}).returncode == 0

    def switch_to(self, database):
        """The clients keep their connections."""
        self.configure(database)
        assert self.command("RELOAD") and self.command("WAIT_CLOSE")

    def kill(self):
        self.process.send_signal(signal.SIGTERM)
        self.process.wait()
