"""The Java for programs that are old on purpose: Spark 3.5 and Alluxio 2.9.

They do not run on Java 25.  All other programs use the `java` in PATH.
"""

import os

ABSENT = "no default-jre-headless (contrib/install-deps --test)"


def home():
    """The JAVA_HOME of Debian's runtime, or None if that is not installed."""
    path = "/usr/lib/jvm/default-java"
    return path if os.path.exists(path + "/bin/java") else None
