"""A Spark job that turns PNG files into a table of small, labelled pictures.

    pipeline_spark.py webhdfs://HOST:PORT/pictures webhdfs://HOST:PORT/table

A picture's label is the first directory of its path.  Nothing in this job is
specific to acached.
"""

import io
import sys

from PIL import Image
from pyspark.sql import SparkSession
from pyspark.sql import functions as F

SIDE = 32


def pixels_of(png: bytes) -> bytes | None:
    """Returns RGB pixels on a white background, or None for an invalid PNG."""
    try:
        small = Image.open(io.BytesIO(png)).convert("RGBA").resize((SIDE, SIDE))
    except (OSError, ValueError):
        return None
    white = Image.new("RGBA", small.size, "white")
    return bytes(Image.alpha_composite(white, small).convert("RGB").tobytes())


def main(source: str, table: str) -> None:
    spark = SparkSession.builder.appName("preprocess").getOrCreate()
    files = spark.read.format("binaryFile").load(
        source, recursiveFileLookup=True, pathGlobFilter="*.png")
    below = F.col("path").substr(len(source) + 2, 4096)
    pixels = F.udf(pixels_of, "binary").asNondeterministic()  # so it runs once
    files.select(
        F.substring_index(below, "/", 1).alias("label"),
        pixels("content").alias("pixels"),
    ).dropna().repartition("label").write.mode("overwrite").partitionBy(
        "label").parquet(table)
    spark.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
