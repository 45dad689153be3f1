"""The container image, built from source as a user builds it."""

import shutil

import container_images
import pytest

pytestmark = [pytest.mark.long, pytest.mark.timeout(3600)]

NAME = "localhost/acached:source"


@pytest.fixture
def archive(workdir):
    if not container_images.is_cached(container_images.offline_base_name()):
        pytest.skip("no base image: contrib/install-deps --test "
                    "--package-tests")
    path = workdir + "/source.tar"
    # Optimizing would take four times as long.
    container_images.build_from_source(path, NAME, CFLAGS="-O0")
    return path


def test_the_image_is_built_from_source_and_serves(archive, own_node, bucket):
    node = own_node
    config = container_images.describe(archive)[1]["config"]
    assert config["User"] == "10001:10001"
    node.import_image(shutil.move(archive, node.dir))

    bucket.put("hello", b"from the bucket")
    release = node.install(bucket, {"image.tag": "source"})
    assert node.job(release.claim, ["cat", "/data/hello"]).wait_succeeded() == \
        "from the bucket"
    for component in ("master", "worker"):
        pod = release.pod(component)
        assert pod.image() == NAME
        assert pod.run("id", "-u") == "10001\n"
        assert "Read-only" in pod.run("touch", "/var/tmp/x", fails=True)
        assert pod.sh("find /usr -path /usr/bin/gcc -o -type f -perm /6000") \
            == ""
        pod.run("test", "-s", "/etc/ssl/certs/ca-certificates.crt")
