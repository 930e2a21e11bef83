FROM docker.io/library/python:3.15-slim
WORKDIR /app
COPY requirements.txt ./
RUN pip install --no-cache-dir --requirement requirements.txt
COPY *.py ./
ENV PYTHONUNBUFFERED=1
USER 65532
ENTRYPOINT ["python3", "service.py"]
CMD ["correct"]
