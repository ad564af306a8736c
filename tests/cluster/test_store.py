"""The S3 server of deploy/compose.yaml admits those who have the keys that its file sets: `make cluster`."""

import shutil
import subprocess

import httpx
import pytest
import yaml
from helpers.slow_project import ROOT, settings, wait_for

boto3 = pytest.importorskip("boto3", reason="needs pip install 'crossfade[servers]'")
exceptions = pytest.importorskip("botocore.exceptions")
pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(shutil.which("weed") is None, reason="needs `weed` of SeaweedFS, which conda-forge has"),
]


def client(secret):
    """A client with the key of deploy/compose.yaml and a password."""
    known = {"aws_access_key_id": "crossfade", "aws_secret_access_key": secret, "region_name": "us-east-1"}
    return boto3.client("s3", endpoint_url="http://127.0.0.1:8333", **known)


def test_the_store_has_room_for_all_buckets_and_takes_its_keys_from_the_environment(tmp_path):
    service = yaml.safe_load((ROOT / "deploy/compose.yaml").read_text())["services"]["store"]
    assert service["environment"]["AWS_ACCESS_KEY_ID"] == "crossfade"
    command = service["command"].replace("/data", str(tmp_path)).split()
    variables = settings(AWS_ACCESS_KEY_ID="crossfade", AWS_SECRET_ACCESS_KEY="right")
    with (
        (tmp_path / "log").open("w") as log,
        subprocess.Popen(
            ["weed", *command, "-ip=127.0.0.1", "-ip.bind=127.0.0.1"], env=variables, stdout=log, stderr=log
        ) as server,
    ):
        try:
            wait_for(lambda: "Added admin identity from AWS environment" in (tmp_path / "log").read_text())
            for bucket in ("other", "mlflow", "dvc"):  # each takes up to seven volumes, as the store's own log does
                client("right").create_bucket(Bucket=bucket)
                client("right").put_object(Bucket=bucket, Key="a", Body=b"weights")
            link = client("right").generate_presigned_url("get_object", {"Bucket": "mlflow", "Key": "a"})
            assert [httpx.get(each, timeout=30).status_code for each in (link, link.split("?")[0])] == [200, 403]
            assert client("right").get_object(Bucket="mlflow", Key="a")["Body"].read() == b"weights"
            with pytest.raises(exceptions.ClientError, match="SignatureDoesNotMatch"):
                client("wrong").get_object(Bucket="mlflow", Key="a")
        finally:
            server.terminate()
