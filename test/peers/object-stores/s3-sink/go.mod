module meridian/peers/s3-sink

go 1.26.0
